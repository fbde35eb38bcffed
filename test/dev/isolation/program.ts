/** A program that runs the schedule in the body of a request, and responds with its outcome. */
import { runSchedule, type Schedule } from './schedule.ts'

/** Simulated statements take a few milliseconds, so one that is still running after a pause waits. */
const SIMULATED = { config: {}, pauseMs: 150, isBlocked: async () => true }

export async function fetch(request: Request): Promise<Response> {
  // The tests send only schedules.
  return Response.json(await runSchedule((await request.json()) as Schedule, SIMULATED))
}
