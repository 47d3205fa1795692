# Starts a load of random transactions at all peers, and returns. report.yml waits for its end.
- name: Load the network
  hosts: peers
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: load}
