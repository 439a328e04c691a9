# The list is deliberately short: these linters find bugs, not style issues.
version: "2"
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
        # Errors from raw system calls on abandoned file descriptors are not actionable.
        - syscall.RawSyscall
        - syscall.RawSyscall6
    errorlint:
      # Sentinels that never leave a package are compared directly.
      comparison: false
    staticcheck:
      # ST1000 is checked by test/archtest, which knows which packages need a comment. The QF checks are only suggestions.
      checks: [all, -ST1000, -ST1003, -QF*]
  exclusions:
    rules:
      # Tests ignore errors on resources that they discard, and contain deliberate misspellings.
      - path: (_test\.go|proxy/enginetest/)
        linters: [errcheck, errorlint, bodyclose, misspell]
      - path: bbb/page\.go # has other languages
        linters: [misspell]
      # An error from closing a read-only or abandoned resource is not actionable.
      - text: 'Error return value of `[^`]*([cC]lose|Close\w+|closeStore|RemoveAll|Set\w*Deadline)` is not checked'
        linters: [errcheck]
formatters:
  enable:
    - gofumpt
