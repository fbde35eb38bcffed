/** An unmodified ES module that imports a CommonJS package and changes that package's state. */
import express from 'express'

const users = Number(Reflect.get(express.response, 'users') ?? 0) + 1
Reflect.set(express.response, 'users', users)

express()
  .get('/', (_request, response) => void response.json(users))
  .listen(80)
