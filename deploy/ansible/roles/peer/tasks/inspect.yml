- name: Check the inventory
  ansible.builtin.assert:
    that:
      - groups.orderers | default([]) | length > 0
      - groups.orderers | difference(groups.peers) | length == 0
    fail_msg: The inventory needs a group orderers, whose hosts are in the group peers too. See inventory.example.ini.
    quiet: true
  run_once: true

- name: Check that no host is left out
  ansible.builtin.assert:
    that: groups.peers | difference(ansible_play_hosts_all) | length == 0
    fail_msg: Each peer's settings name other peers, so run up.yml without --limit.
    quiet: true
  run_once: true

- name: Ask for the architecture
  ansible.builtin.command: dpkg --print-architecture
  register: peer_architecture
  changed_when: false

- name: Ask whether the peer runs
  ansible.builtin.command: systemctl is-active grapevine
  register: peer_active
  changed_when: false
  failed_when: false

- name: Look for a genesis
  ansible.builtin.stat:
    path: "{{ peer_home }}/genesis.json"
  register: peer_genesis

- name: Check that the hosts are of one network
  ansible.builtin.assert:
    that: ansible_play_hosts | map('extract', hostvars, ['peer_genesis', 'stat']) | selectattr('exists') | map(attribute='checksum') | unique | length < 2
    fail_msg: Hosts have different genesis files. Remove the peers of the other network with down.yml --limit HOST -e grapevine_remove=true.
    quiet: true
  run_once: true

- name: Tell running peers from the others
  ansible.builtin.group_by:
    key: "grapevine_{{ 'running' if peer_active.rc == 0 else 'stopped' }}"
  changed_when: false

- name: Make the directory for the output
  ansible.builtin.file:
    path: "{{ grapevine_output }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false
  run_once: true

- name: Build the package
  when: not grapevine_package
  delegate_to: localhost
  become: false
  run_once: true
  block:
    - name: Ask for the version of this checkout
      ansible.builtin.command:
        argv: ["{{ playbook_dir }}/../../scripts/package.sh", --version]
      register: peer_version
      changed_when: false

    - name: Build the package of this checkout, which takes minutes
      ansible.builtin.command:
        argv: ["{{ playbook_dir }}/../../scripts/package.sh", --dir, "{{ grapevine_output }}", "linux-{{ item }}"]
        creates: "{{ grapevine_output }}/grapevine_{{ peer_version.stdout }}_{{ item }}.deb"
      loop: "{{ ansible_play_hosts | map('extract', hostvars, ['peer_architecture', 'stdout']) | unique }}"

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ grapevine_package or grapevine_output ~ '/grapevine_' ~ peer_version.stdout ~ '_' ~ peer_architecture.stdout ~ '.deb' }}"
    dest: /var/cache/grapevine.deb
    mode: "0644"

- name: Ask whether the host is a container, which has the UDP buffers of its host
  ansible.builtin.command: systemd-detect-virt --container
  register: peer_container
  changed_when: false
  failed_when: false

- name: Enlarge the UDP buffers
  ansible.builtin.copy:
    content: |
      net.core.rmem_max = 3670016
      net.core.wmem_max = 3670016
    dest: /etc/sysctl.d/60-grapevine.conf
    mode: "0644"
  register: peer_buffers
  when: peer_container.rc != 0

- name: Apply the size of the buffers
  ansible.builtin.systemd:
    name: systemd-sysctl
    state: restarted
  when: peer_buffers is changed
