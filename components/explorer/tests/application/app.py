"""The service `inventory` of ui/tests/application.test.ts. It knows nothing of tracing. The file `slow` slows one route down."""

import os
import sqlite3
import time
from contextlib import closing
from pathlib import Path

from flask import Flask

app = Flask(__name__)


def select(product: int) -> str:
    with closing(sqlite3.connect(":memory:")) as database:
        return str(database.cursor().execute("SELECT ? * 7", (product,)).fetchone()[0])


def stock(product: int) -> str:
    if Path("slow").exists():
        time.sleep(0.3)
    return select(product)


app.add_url_rule("/prices/<int:product>", view_func=select)
app.add_url_rule("/stock/<int:product>", view_func=stock)
app.run("127.0.0.1", int(os.environ["PORT"]))
