# A short list on purpose: each linter here finds faults, not tastes.
version: "2"
run:
  timeout: 10m
linters:
  default: none
  enable:
    - bodyclose
    - errcheck
    - errorlint
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - staticcheck
    - unconvert
    - unused
  settings:
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        # Raw calls on descriptors that are given up.
        - syscall.RawSyscall
        - syscall.RawSyscall6
    errorlint:
      # Sentinels that never leave a package are compared directly.
      comparison: false
    staticcheck:
      # ST1000 is checked by test/archtest, which knows which packages need a comment. QF are suggestions.
      checks: [all, -ST1000, -ST1003, -QF*]
  exclusions:
    rules:
      # Tests close and write to things that they are about to throw away, and misspell on purpose.
      - path: (_test\.go|proxy/enginetest/)
        linters: [errcheck, errorlint, bodyclose, misspell]
      - path: bbb/page\.go # has other languages
        linters: [misspell]
      # Closing something that was only read, or that is given up anyway, has no error to act on.
      - text: 'Error return value of `[^`]*([cC]lose|Close\w+|closeStore|RemoveAll|Set\w*Deadline)` is not checked'
        linters: [errcheck]
formatters:
  enable:
    - gofumpt
