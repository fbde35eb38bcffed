/** Starts a worker in each evaluation of this module, and reports the listeners of the process. */
import { type RunningWorker, startWorker } from 'holdfast'
import { greeting } from '../../greetings'
import { TEXT } from '../../text'

let worker: Promise<RunningWorker> | undefined

export async function GET(): Promise<Response> {
  await (worker ??= startWorker({ workflows: [greeting] }))
  const listeners = process.eventNames().map((name) => [String(name), process.listenerCount(name)])
  return Response.json({ text: TEXT, listeners: Object.fromEntries(listeners) })
}
