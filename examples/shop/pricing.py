"""Pricing, in FastAPI: it computes an order's total from the storefront's price list."""

import os

import httpx
import quorate.asgi
import quorate.httpx
from fastapi import FastAPI, HTTPException, Request, Response
from pydantic import BaseModel, PositiveInt

client = quorate.AsyncClient()  # Quorate
http = httpx.AsyncClient(transport=quorate.httpx.AsyncTransport(client), timeout=30)  # Quorate

api = FastAPI()


class Order(BaseModel):
    item: str
    quantity: PositiveInt


@api.post("/quotes")
async def quote(order: Order) -> dict[str, str | int]:
    prices = (await http.get("http://storefront/prices")).raise_for_status().json()
    if order.item not in prices:
        raise HTTPException(404, f"no such item; choose one of {', '.join(prices)}")
    return order.model_dump() | {"total": prices[order.item] * order.quantity}


@api.post("/catalog", status_code=204)
async def publish_catalog() -> None:
    """Stores the price list. The lock keeps a slow replica from overwriting a newer list."""
    try:
        async with client.lock("publishing-catalog") as guard:
            prices = (await http.get("http://storefront/prices")).raise_for_status()
            await guard.put("catalog", prices.content)
    except quorate.LockLostError:
        raise HTTPException(409, "another replica has taken over") from None


@api.api_route("/echo", methods=["GET", "POST"], include_in_schema=False)
async def echo(request: Request) -> Response:
    return Response(await request.body() or b"{}", media_type="application/json")


app = quorate.asgi.register(api, client, "pricing", os.environ["ADDRESS"])  # Quorate
