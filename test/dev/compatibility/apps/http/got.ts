/** A shop that uses got. */
import got from 'got'
import { PROVIDER, startShop, TIMEOUT_MS } from './shop.ts'

const client = got.extend({
  prefixUrl: PROVIDER,
  timeout: { request: TIMEOUT_MS },
  retry: { limit: 1, methods: ['POST'] },
})

startShop(async ({ headers, body }) => client.post('charges', { headers, body }).json())
