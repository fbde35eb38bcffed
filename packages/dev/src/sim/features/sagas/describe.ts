/**
 * Describes saga faults and saga changes for failure reports, replays and diagrams.
 */
import type { TraceStep } from '../../kernel/trace.ts'

const SAGA_FAULT = /^(saga-[a-z-]+):([^/]+)\/([^ #]+) ?([^#]*)#\d+$/
const SAGA_EVENT = /type=saga saga=(\S+) id=(.*?) change=(\S+) step=(\S+) detail=(.*) traceId=/s

/** Describes a fault that was directed at a saga, or returns `undefined` for any other fault. */
export function describeSagaFault(fault: string): string | undefined {
  const [, kind = '', saga, name, detail = ''] = SAGA_FAULT.exec(fault) ?? []
  const step = `step '${name}' of saga ${saga}`
  const subject = detail.endsWith('compensation') ? `the compensation of ${step}` : step
  switch (kind) {
    case 'saga-refusal':
      return `${step} received the business error ${detail}`
    case 'saga-response-loss':
      return `every response to one attempt of ${subject} was lost`
    case 'saga-crash':
      return `the process crashed ${detail.split(' ', 1)[0]} ${subject}`
    case 'saga-cancel':
      return `saga ${saga} was canceled at step '${name}'`
    case 'saga-late-call':
      return `the call of ${step} was held back until its compensation`
    default:
      return undefined
  }
}

/** Describes a saga's telemetry event in the trace, such as `checkout o1: reserve step-started`. */
export function describeSagaChange(traced: string): string | undefined {
  const [, saga, id, change, step, detail] = SAGA_EVENT.exec(traced) ?? []
  if (change === undefined) return undefined
  const subject = step === 'undefined' ? change : `${step} ${change.replace(/^step-/, '')}`
  return `${subject} (${saga} ${id})${detail === 'undefined' ? '' : `: ${detail}`}`
}

/** Lists the steps that a saga ran and undid, if the failure needs a fault that was directed at it. */
export function summarizeSaga(
  faults: readonly string[],
  steps: readonly TraceStep[],
): string | undefined {
  const fault = faults.findLast((each) => SAGA_FAULT.test(each))
  if (fault === undefined) return undefined
  const [, , name = ''] = SAGA_FAULT.exec(fault) ?? []
  const ordinal = Number(fault.slice(fault.lastIndexOf('#') + 1))
  const changes = steps.flatMap(({ kind, detail }) => {
    const [, saga, id, change, step] = (kind === 'telemetry' && SAGA_EVENT.exec(detail)) || []
    return name.endsWith(`:${saga}`) && change !== 'signal-unmatched' ? [{ id, change, step }] : []
  })
  const id = [...new Set(changes.map((each) => each.id))][ordinal]
  const list = (change: string): string =>
    changes
      .filter((each) => each.id === id && each.change === change)
      .map(({ step }) => step)
      .join(', ') || 'no step'
  return `Saga ${name} ${id} completed ${list('step-completed')}, and compensated ${list('step-compensated')}.`
}
