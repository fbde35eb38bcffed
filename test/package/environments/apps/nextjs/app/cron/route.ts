/** Runs the work that is due, as on a platform without long-running processes. */
import { startWorker } from 'holdfast'
import { greeting } from '../../greetings'

export async function GET(): Promise<Response> {
  const worker = await startWorker({ workflows: [greeting] })
  try {
    return Response.json(await worker.settle({ timeout: '45s' }))
  } finally {
    await worker.drain()
  }
}
