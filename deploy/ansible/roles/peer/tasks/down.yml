- name: End the load
  ansible.builtin.shell: if systemctl --quiet is-active grapevine-load; then systemctl stop grapevine-load && echo ended; fi
  register: peer_load_ended
  changed_when: peer_load_ended.stdout != ''

- name: Ask whether the package is installed
  ansible.builtin.stat:
    path: /usr/bin/peer
  register: peer_program

- name: Stop the peer, also for the next boot
  ansible.builtin.systemd:
    name: grapevine
    state: stopped
    enabled: false
  when: peer_program.stat.exists

- name: Remove the peer
  when: grapevine_remove | bool
  block:
    - name: Remove the package and the settings
      ansible.builtin.command:
        cmd: dpkg --purge grapevine
        removes: /var/lib/dpkg/info/grapevine.list

    - name: Delete the key, the ledger, and the files of the playbooks
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: ["{{ peer_home }}", "{{ peer_load }}", /etc/grapevine, /var/cache/grapevine.deb, /etc/sysctl.d/60-grapevine.conf]
