# Starts a load of random transactions at all peers, and returns. report.yml waits for its end.
- name: Load the network
  hosts: peers
  become: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: load}
