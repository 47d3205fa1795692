# Checks the ledgers, and reports how the blocks spread.
- name: Report on the network
  hosts: peers
  order: sorted
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: report}
