# Installs and starts a peer on each host. Run again, it adds new hosts, and updates the others one at a time.
- name: Look at the hosts
  hosts: peers
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: inspect}

- name: Install where no peer runs
  hosts: peers:!grapevine_running
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: install}

- name: Make the network, and start the peers
  hosts: peers
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: network}

- name: Update the running peers, one at a time
  hosts: peers:&grapevine_running
  become: true
  serial: 1
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: update}

- name: Wait for all peers
  hosts: peers
  become: true
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: peer, tasks_from: ready}
