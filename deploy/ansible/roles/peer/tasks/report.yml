- name: Wait until the load has ended
  ansible.builtin.shell: while systemctl --quiet is-active grapevine-load; do sleep 0.5; done
  changed_when: false

- name: Wait for the peer
  ansible.builtin.import_tasks: ready.yml

- name: Read what the load has left
  ansible.builtin.shell: if [ -e {{ peer_load }}/{{ item }} ]; then cat {{ peer_load }}/{{ item }}; fi
  loop: [result.json, acknowledged]
  register: peer_loaded
  changed_when: false

- name: Note the result of the load
  ansible.builtin.set_fact:
    peer_result: "{{ peer_loaded.results[0].stdout | default('{}', true) | from_json }}"

- name: Make a temporary directory
  ansible.builtin.tempfile:
    state: directory
  register: peer_temporary
  changed_when: false

- name: Compare and report
  block:
    - name: Join the acknowledged transactions of all peers
      ansible.builtin.copy:
        content: "{{ ansible_play_hosts | map('extract', hostvars, ['peer_loaded', 'results', 1, 'stdout']) | select | join('\n') }}"
        dest: "{{ grapevine_output }}/acknowledged"
        mode: "0644"
      delegate_to: localhost
      become: false
      run_once: true
      changed_when: false

    - name: Copy the acknowledged transactions to each peer
      ansible.builtin.copy:
        src: "{{ grapevine_output }}/acknowledged"
        dest: "{{ peer_temporary.path }}/acknowledged"
        mode: "0644"
      changed_when: false

    - name: Check that the chain has each of them once
      ansible.builtin.command: peer tx check {{ peer_temporary.path }}/acknowledged --output json
      register: peer_check
      changed_when: false
      failed_when: peer_check.rc not in [0, 6]

    - name: Ask for the block at the height that all peers have
      ansible.builtin.command: peer block get {{ height }} --output json
      vars:
        height: "{{ ansible_play_hosts | map('extract', hostvars, ['peer_check', 'stdout']) | map('from_json') | map(attribute='height') | min }}"
      when: height | int > 0
      register: peer_block
      changed_when: false

    - name: Ask for the status
      ansible.builtin.command: peer status --output json
      register: peer_status
      changed_when: false

    - name: Write the log of this network into a file
      ansible.builtin.shell: >-
        journalctl -u grapevine -o cat --all --since "@$(stat -c %Y {{ peer_home }}/genesis.json)" >{{ peer_temporary.path }}/log
      changed_when: false

    - name: Fetch the log
      ansible.builtin.fetch:
        src: "{{ peer_temporary.path }}/log"
        dest: "{{ grapevine_output }}/logs/{{ inventory_hostname }}.log"
        flat: true
      changed_when: false

    - name: Copy all logs to one host, which has the program
      ansible.builtin.copy:
        src: "{{ grapevine_output }}/logs"
        dest: "{{ peer_temporary.path }}"
        mode: "0644"
      run_once: true
      changed_when: false

    - name: Ask how the blocks spread
      ansible.builtin.command:
        cmd: peer block report {{ ansible_play_hosts | map('regex_replace', '$', '.log') | join(' ') }}
        chdir: "{{ peer_temporary.path }}/logs"
      register: peer_spread
      run_once: true
      changed_when: false
  always:
    - name: Delete the temporary directory
      ansible.builtin.file:
        path: "{{ peer_temporary.path }}"
        state: absent
      changed_when: false

- name: Judge the ledgers
  ansible.builtin.set_fact:
    peer_agree: "{{ ansible_play_hosts | map('extract', hostvars, 'peer_block') | selectattr('stdout', 'defined') | map(attribute='stdout') | map('from_json') | map(attribute='header.id') | unique | length < 2 }}"
    peer_complete: "{{ ansible_play_hosts | map('extract', hostvars, ['peer_check', 'rc']) | max == 0 }}"

- name: Write the report
  ansible.builtin.template:
    src: report.txt.j2
    dest: "{{ grapevine_output }}/report.txt"
    mode: "0644"
  delegate_to: localhost
  become: false
  run_once: true
  changed_when: false

- name: Show the end of the report
  ansible.builtin.debug:
    msg: "{{ (lines[:1] + lines[1:][-(ansible_play_hosts | length + 10):]) | join('\n') }}"
  vars:
    lines: "{{ lookup('file', grapevine_output ~ '/report.txt').splitlines() }}"
  run_once: true

- name: Check the ledgers
  ansible.builtin.assert:
    that: [peer_agree, peer_check.rc == 0]
    fail_msg: "The ledgers agree: {{ peer_agree }}. Transactions: {{ (peer_check.stdout | from_json).problems }}"
    quiet: true
