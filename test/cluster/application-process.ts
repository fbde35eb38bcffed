/** The entry point of an application host: `application-process.ts HOST SYSTEM REPLICATION DATA`. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { serve, type System, system } from 'holdfast/services'
import { createRecorder } from './recorder.ts'

/** The exit code of a failed start, which is expected while the database is down. */
const START_FAILED = 75

const [host = '', name = '', replication = '', directory = ''] = process.argv.slice(2)

async function declareExample(): Promise<System> {
  const example =
    name === 'market'
      ? (await import('../../examples/market/system.ts')).market
      : (await import('../../examples/bank/system.ts')).banking
  const recorder = createRecorder({
    name: `${name}Recorder`,
    instance: `${host} ${process.pid}`,
    pauseFile: join(directory, `pause-${name}`),
  })
  const durability = replication === 'quorum' ? 'quorum' : 'server'
  // The cluster has one database for each service, and its workload uses no carts.
  const hosted = example.services.filter((each) => each.db.sharding === undefined)
  const services = [...hosted, recorder].map((each) =>
    Object.assign({}, each, { db: { ...each.db, durability } } as const),
  )
  return system(example.name, { services, external: example.external })
}

const declared =
  name === 'combined' ? (await import('../combined/system.ts')).combined : await declareExample()

// This lets the driver verify that a clock skew is in effect.
setInterval(() => writeFileSync(join(directory, host, 'time'), String(Date.now())), 500)

try {
  await serve(declared, {
    onTelemetry: (event) => {
      if (!['error', 'lease', 'lifecycle', 'breaker'].includes(event.type)) return
      const error = event.type === 'error' ? String(event.error) : undefined
      console.log(new Date().toISOString(), JSON.stringify({ ...event, error }))
    },
  })
} catch (error) {
  console.error(String(error))
  process.exit(START_FAILED)
}
