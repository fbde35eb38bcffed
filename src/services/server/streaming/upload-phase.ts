/**
 * Runs the part of a request in which its files arrive. It has the upload's time limit, and the
 * request's own deadline starts again when it ends.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { withDeadline } from '../../../core/base/world/wait.ts'
import { uploadTimeoutMs } from '../../../calls/model/upload.ts'
import { startTimeout } from '../stages.ts'
import { type RequestContext, runForTransfer, type ServerContext, slotOwnerOf } from '../types.ts'
import { slowUploadError, type Upload } from './upload.ts'

/**
 * Runs `work`, and then reads the rest of the upload.
 *
 * @throws the failure of the upload if it has one, which is the likely cause of any error of `work`.
 */
export async function runUploadPhase<T>(
  server: ServerContext,
  incoming: RequestContext,
  upload: Upload,
  work: () => Promise<T>,
): Promise<T> {
  const { clock, timers } = server.serviceContext.world
  const { request, timed: previous } = incoming
  if (previous?.isTimedOut === true) throw previous.reason
  const requestMs = incoming.deadline.atMs - incoming.startedMs
  const timeoutMs = uploadTimeoutMs(upload.options)
  const respond = (): HoldfastError => {
    const reason = upload.stop(timeoutError(upload, timeoutMs))
    incoming.continuation?.respondEarly(reason)
    return reason
  }
  const timed = withDeadline(timers, timeoutMs, respond, request.abort ?? request)
  const transfer = {
    stop(reason: HoldfastError): void {
      upload.stop(reason)
      timed.onTime()
    },
  }
  previous?.release()
  incoming.timed = timed
  incoming.deadline = Deadline.in(clock, timeoutMs)
  incoming.upload = { sinceMs: clock.monotonicMs() }
  if (incoming.admitted !== undefined) server.loadMonitor.leave(incoming.admitted)
  incoming.admitted = undefined
  try {
    server.transfers.enter('uploads', slotOwnerOf(incoming), transfer)
    const result = await runForTransfer(incoming, work)
    await upload.finish()
    timed.release()
    incoming.deadline = Deadline.in(clock, requestMs)
    startTimeout(server, incoming, requestMs)
    return result
  } catch (error) {
    throw upload.failure ?? error
  } finally {
    incoming.upload.untilMs = clock.monotonicMs()
    server.transfers.leave(transfer)
  }
}

function timeoutError(upload: Upload, timeoutMs: number): HoldfastError {
  if (upload.isWaitingForClient)
    return slowUploadError(`the files did not arrive within ${timeoutMs} ms`)
  const detail = `the prepare phase did not finish within the upload's timeout of ${timeoutMs} ms`
  return new HoldfastError('HF_DEADLINE_EXPIRED', { detail })
}
