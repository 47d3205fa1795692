# Stops the peers. With grapevine_remove=true it also deletes them, with their keys and ledgers.
- name: End the network
  hosts: peers
  become: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: down}
