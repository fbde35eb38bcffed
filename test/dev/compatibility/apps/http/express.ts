/** A ledger on Express. */
import express from 'express'
import { charge } from './ledger.ts'

express()
  .use(express.json())
  .post('/charges', (request, response, next) => {
    charge(request.body.order, request.get('idempotency-key')).then(
      () => response.status(201).json({ charged: true }),
      next,
    )
  })
  .listen(3000, '0.0.0.0')
