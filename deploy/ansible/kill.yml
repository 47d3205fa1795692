# Kills the peers of grapevine_victims, by default the first orderer.
- name: Kill peers
  hosts: peers
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: kill}
