# Limits the Service "app" with the policy "web", on limitd's Helm chart in the namespace "default".
#
# Kubernetes retired ingress-nginx in March 2026, and it gets no more security fixes. If you still
# run it, point auth-url at limitd, and list the controller's pods in http.trusted_proxies. The
# controller itself was not run.
#
#   - Every refusal reaches the client as 403, unless the controller allows the example's snippets.
#   - The password is in a ConfigMap, so give its user only limit and its policies.
#   - The controller does not verify the node's certificate.
#   - The client chooses host, so give each Ingress its own policy instead of matching on it.
#   - Do not set auth-cache-key, because a cached admission is not counted.
apiVersion: v1
kind: ConfigMap
metadata:
  name: limitd-headers
data:
  Limitd-Authorization: Bearer gateway:change-me
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://limitd.default.svc.cluster.local:8380/v1/auth/web/ingress-nginx
    nginx.ingress.kubernetes.io/auth-proxy-set-headers: default/limitd-headers
    nginx.ingress.kubernetes.io/auth-response-headers: Limitd-Flags
    # The controller answers preflights before the check. Name your site here and in the server-snippet.
    nginx.ingress.kubernetes.io/enable-cors: "true"
    nginx.ingress.kubernetes.io/cors-allow-origin: https://www.example.com
    nginx.ingress.kubernetes.io/cors-allow-headers: Authorization, Content-Type, X-Api-Key
    nginx.ingress.kubernetes.io/cors-allow-credentials: "false"
    nginx.ingress.kubernetes.io/cors-expose-headers: Retry-After
    # The snippets give a refusal its real status. If the controller does not allow snippets,
    # remove both, and every refusal is a 403.
    nginx.ingress.kubernetes.io/configuration-snippet: |
      auth_request_set $limitd_status $upstream_http_limitd_status;
      auth_request_set $limitd_wait $upstream_http_retry_after;
      error_page 403 = @limitd_denied;
    nginx.ingress.kubernetes.io/server-snippet: |
      location @limitd_denied {
        add_header Access-Control-Allow-Origin https://www.example.com always;
        add_header Access-Control-Expose-Headers Retry-After always;
        add_header Cache-Control no-store always;
        add_header Retry-After $limitd_wait always;
        if ($limitd_status = 429) { return 429; }
        if ($limitd_status = 403) { return 403; }
        if ($limitd_status = 402) { return 402; }
        if ($limitd_status = 503) { return 503; }
        if ($limitd_status = 400) { return 400; }
        if ($limitd_status) { return 500; }
        return 403;
      }
spec:
  ingressClassName: nginx
  rules:
    - host: app.example
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: { name: app, port: { number: 3000 } }
