"""A Django site whose LoginView counts only wrong passwords. The limit is in urls.py.

In this directory:

    pip install ../../../sdk/python django pytest
    pytest                                # needs limitd on the PATH, or LIMITD_BIN
    limitd dev --policy ../../policies/01-login.toml &
    export DJANGO_SETTINGS_MODULE=settings
    python -m django migrate
    python -m django createsuperuser
    python -m django runserver            # then open http://127.0.0.1:8000/login/
"""

import secrets
from pathlib import Path

HERE = Path(__file__).parent

SECRET_KEY = secrets.token_hex()  # a real site keeps its key
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
ROOT_URLCONF = "urls"
LOGIN_REDIRECT_URL = "/"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": HERE / "db.sqlite3"}}
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": [HERE / "templates"]}]
