- name: Wait until the peer is ready
  ansible.builtin.shell: |
    until reason=$(peer health --ready 2>&1); do
      [ "$SECONDS" -lt {{ grapevine_ready_seconds | int }} ] || { echo "$reason" >&2; exit 1; }
      sleep 0.5
    done
  args:
    executable: /bin/bash
  changed_when: false
