# Sites for "lbctl apply -f FILE". Each one gets HTTPS with a certificate that renews itself.
sites:
  # The shortest form is a host and its backend.
  blog.example.com: 10.0.2.15:8080

  shop.example.com:
    aliases: [www.shop.example.com]
    backends: [10.0.1.15:8080, 10.0.1.16:8080]
    health: /healthz
    compress: true
    rate_limit: {requests_per_second: 100, per: client_ip}
    response_headers: {X-Frame-Options: DENY}
    # A path behaves like the enclosing path in everything that it does not set.
    paths:
      /api: 10.0.1.20:9000
      /admin:
        access: {allow: [192.0.2.0/24]}
      /admin/upload:
        max_body: 100MB

  old-shop.example.com:
    redirect: https://shop.example.com
