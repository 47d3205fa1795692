- name: Make the directory of the load
  ansible.builtin.file:
    path: "{{ peer_load }}"
    state: directory
    owner: grapevine
    mode: "0755"

- name: Look at what earlier loads have acknowledged
  ansible.builtin.stat:
    path: "{{ peer_load }}/acknowledged"
    get_checksum: false
  register: peer_earlier

- name: Start the load, which goes on by itself
  ansible.builtin.command:
    argv:
      - systemd-run
      - --unit=grapevine-load
      - --collect
      - --uid=grapevine
      - --property=StandardOutput=truncate:{{ peer_load }}/result.json
      - --property=StandardError=journal
      - peer
      - tx
      - load
      - --rate={{ grapevine_rate | float / ansible_play_hosts | length }}
      - --duration={{ grapevine_duration }}
      - --size={{ grapevine_size }}
      - --acknowledged={{ peer_load }}/acknowledged
      - --output=json
  changed_when: true

- name: Wait until the peer has acknowledged a transaction
  ansible.builtin.shell: |
    until [ "$(stat -c %s {{ peer_load }}/acknowledged 2>/dev/null || echo 0)" -gt {{ peer_earlier.stat.size | default(0) }} ]; do
      systemctl --quiet is-active grapevine-load || { journalctl -u grapevine-load -n 5 -o cat >&2; exit 1; }
      sleep 0.2
    done
  changed_when: false
