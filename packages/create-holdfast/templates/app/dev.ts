// `npm run dev`: runs the application with a fake vendor and known passwords, on this machine only.
import { installFakeVendor } from './vendor-fake.ts'

Object.assign(process.env, { HOST: '127.0.0.1', API_TOKEN: 'dev', CONSOLE_PASSWORD: 'dev' })
installFakeVendor((effect) => console.log(`Fake vendor: ${effect}`))

const { port } = await import('./main.ts')

console.log(`
Place an order. If you repeat the request, the card is still charged once:
  curl 127.0.0.1:${port}/orders -H 'Authorization: Bearer dev' -H 'Idempotency-Key: 1' --json '{"product":"mug"}'
Open the console, and sign in as admin with the password dev:
  http://127.0.0.1:${port}/console
Press Ctrl-C to stop.
`)
