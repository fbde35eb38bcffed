// Replace these two functions with your own login. Each rejects everyone while its variable is not set.
import { hash, timingSafeEqual } from 'node:crypto'
import type { Request } from 'express'

/** Returns the customer who sent a request. `API_TOKEN` is the token of the only customer. */
export function findCustomer(req: Request) {
  const token = process.env['API_TOKEN']
  return token && hasAuthorization(req, `Bearer ${token}`) ? 'ada@example.com' : undefined
}

/** Returns the user of the console, who signs in as `admin` with `CONSOLE_PASSWORD`. */
export function findStaff(req: Request) {
  const password = process.env['CONSOLE_PASSWORD']
  if (!password) return undefined
  if (hasAuthorization(req, `Basic ${Buffer.from(`admin:${password}`).toString('base64')}`))
    return { name: 'admin', canView: true, canReadPayloads: true, canChange: true }
  // This header makes the browser ask for the name and the password.
  req.res?.set('www-authenticate', 'Basic realm="Console", charset="UTF-8"')
  return undefined
}

/** Compares hashes in constant time, so that the response time reveals nothing about the secret. */
function hasAuthorization(req: Request, expected: string) {
  const given = req.get('authorization') ?? ''
  return timingSafeEqual(hash('sha256', given, 'buffer'), hash('sha256', expected, 'buffer'))
}
