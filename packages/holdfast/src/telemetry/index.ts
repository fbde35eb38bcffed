/**
 * Telemetry events, W3C trace context, and the context of the request that is being handled.
 */
export { currentContext, inContext, type PublicClient, type WorkContext } from './context.ts'
export type { Fact, Observe } from './events.ts'
export { addFrameworkFolder, isOwn, placeOf } from './source-location.ts'
export {
  childTrace,
  childTraceparent,
  formatTraceparent,
  type Luggage,
  luggageIn,
  newTrace,
  parseTraceparent,
  type Trace,
} from './trace-context.ts'
