/**
 * An unmodified CommonJS program that loads one of its modules lazily and uses a package with
 * module-level state.
 */
const { createServer } = require('node:http')
const express = require('express')
const shelf = require('./shelf.cjs')

express.response.users = (express.response.users ?? 0) + 1
const { users } = express.response

createServer((_request, response) => {
  const isSame = require('./shelf.cjs') === shelf
  response.end(JSON.stringify({ isSame, users, count: require('./shelf.cjs').next() }))
}).listen(80)
