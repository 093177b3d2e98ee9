import os
import secrets

SECRET_KEY = os.getenv("SECRET_KEY") or secrets.token_hex()
ALLOWED_HOSTS = ["localhost", "127.0.0.1"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
USE_TZ = True

# PGHOST and PGPORT may list a primary and its standbys.
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.getenv("PGDATABASE", "shop"),
        "CONN_MAX_AGE": 600,
        "OPTIONS": {"target_session_attrs": "read-write", "connect_timeout": 5},
    }
}
