// The service `web` of ui/tests/application.test.ts. It knows nothing of tracing.
const express = require('express')

const app = express()
for (const route of ['stock', 'prices'])
  app.get(`/products/:id/${route}`, async (request, response) => {
    const answer = await fetch(`http://127.0.0.1:${process.env.INVENTORY_PORT}/${route}/${request.params.id}`)
    response.status(answer.status).send(await answer.text())
  })
app.listen(Number(process.env.PORT), '127.0.0.1')
