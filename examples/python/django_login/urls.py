import os

from django.contrib.auth.forms import AuthenticationForm, UsernameField
from django.contrib.auth.views import LoginView
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.urls import path
from django.utils.decorators import method_decorator
from django.views.generic import TemplateView

import limitd
from limitd.django import hold_of, rate_limit, remote_ip

limits = limitd.Client(os.environ.get("LIMITD_ADDR", "127.0.0.1:6380"))


def attempt(request: HttpRequest) -> limitd.Call:
    # Clean the name as the form does, or each other spelling of it would get its own tries.
    user = UsernameField().to_python(request.POST.get("username"))
    device = request.get_signed_cookie("device", default="new", salt=user)
    return limitd.Call(policy="login", attributes={"user": user, "ip": remote_ip(request), "device": device})


def refused(request: HttpRequest, refusal: limitd.Refusal) -> HttpResponse:
    return render(request, "refused.html", {"refusal": refusal}, status=refusal.status)


@method_decorator(rate_limit(limits, attempt, settle=lambda _: "fail", on_refusal=refused), name="post")
class LimitedLoginView(LoginView):
    def form_valid(self, form: AuthenticationForm) -> HttpResponse:
        hold_of(self.request).report(ok=True)
        response = super().form_valid(form)
        user = form.cleaned_data["username"]  # as the salt, it makes the cookie valid for this name alone
        response.set_signed_cookie("device", "known", salt=user, max_age=365 * 86400, secure=True, httponly=True)
        return response


urlpatterns = [
    path("login/", LimitedLoginView.as_view()),
    path("", TemplateView.as_view(template_name="home.html")),
]
