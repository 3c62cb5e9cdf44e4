apiVersion: v2
name: limitd
description: Replicated rate limiter that speaks the Redis protocol
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.25.0-0"
