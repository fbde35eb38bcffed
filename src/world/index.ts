/**
 * The only seam to time, timers, randomness and the network.
 *
 * Whatever Holdfast does passes through a `World`. In production it is Node's; in the simulation
 * one seed decides every answer it gives. Code that asks nothing else can be replayed.
 */
export type { Armed, Clock, Due, Network, Random, Timers, World } from './world.ts'
export type {
  Abort,
  AbortListener,
  Address,
  IncomingRequest,
  Listener,
  OutgoingRequest,
  Transport,
  WireHandler,
  WireResponse,
} from './wire.ts'
export {
  afterIfAlive,
  afterPromises,
  endOfTurn,
  nodeClock,
  nodeRandom,
  nodeTimers,
  nodeWheel,
  utf8,
} from './node.ts'
export { ACCEPT_ENCODING, decompress } from './decompress.ts'
export { sleep, timerAt, TimedSignal, withDeadline, type Reason } from './wait.ts'
export { randomHex, randomInteger, uuid } from './random.ts'
export { isoMoment, momentOf, momentOfHttp, parseTimestamp } from './moment.ts'
export { FNV_OFFSET_BASIS, fnv1aBytes, fnv1aStep, fnv1aString } from './fnv.ts'
