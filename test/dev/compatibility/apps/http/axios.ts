/** A shop that uses axios. */
import axios from 'axios'
import { PROVIDER, startShop, TIMEOUT_MS } from './shop.ts'

const client = axios.create({ baseURL: PROVIDER, timeout: TIMEOUT_MS })

startShop(async ({ headers, body }) => (await client.post('/charges', body, { headers })).data)
