"""`POST /NAME` counts a visit."""

from django.db import transaction
from django.http import HttpRequest, JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST

from .models import Guest


def visit(request: HttpRequest, name: str) -> JsonResponse:
    with transaction.atomic():
        guest, _ = Guest.objects.select_for_update().get_or_create(name=name)
        guest.visits += 1
        guest.details.update(request.POST.dict())
        guest.save()
    return JsonResponse({"visits": guest.visits})


urlpatterns = [path("<name>", require_POST(visit))]
