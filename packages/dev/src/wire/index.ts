/**
 * The client's side of PostgreSQL's wire protocol, for the simulator's two database engines.
 */
export {
  type BackendResponse,
  type EncodedMessages,
  type Field,
  type Notification,
  parseResponse,
  Writer,
} from './protocol.ts'
export { type Column, decodeRows, encodeParameters, parseRowCount, toColumn } from './values.ts'
