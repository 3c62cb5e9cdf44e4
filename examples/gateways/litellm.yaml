# LiteLLM's proxy with the budgets of litellm-policy.toml. See docs/litellm.md.
model_list:
  - model_name: gpt-4o-mini
    litellm_params:
      model: openai/gpt-4o-mini
      api_key: os.environ/OPENAI_API_KEY

litellm_settings:
  callbacks: limitd.litellm.budgets

router_settings:
  # All attempts share one hold, which lasts 15 minutes.
  timeout: 300
  num_retries: 1

general_settings:
  master_key: os.environ/LITELLM_MASTER_KEY
