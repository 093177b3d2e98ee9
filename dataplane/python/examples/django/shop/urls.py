from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import path

from fairlead.django import enqueue

from .models import Invoice
from .operations import Export, export_invoice


@transaction.atomic
def invoice(request: HttpRequest, tenant: str, number: int) -> HttpResponse:
    # A real application takes the tenant from the signed-in user.
    if request.method != "PUT":
        return HttpResponse(get_object_or_404(Invoice, tenant=tenant, number=number).export)
    _, created = Invoice.objects.get_or_create(tenant=tenant, number=number)
    if created:
        enqueue(export_invoice(Export(number)), tenant=tenant)
    return HttpResponse(status=202)


urlpatterns = [path("<slug:tenant>/invoices/<int:number>", invoice)]
