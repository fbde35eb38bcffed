/**
 * The messages of PostgreSQL's wire protocol, for a client and for a server.
 */
export {
  AUTHENTICATION_OK,
  backendKeyData,
  BIND_COMPLETE,
  CLOSE_COMPLETE,
  commandComplete,
  EMPTY_QUERY,
  errorResponse,
  isNotice,
  NEGOTIATE_VERSION,
  NO_DATA,
  NO_PARAMETERS,
  NO_TRANSACTION_WARNING,
  notificationResponse,
  parameterStatus,
  PARSE_COMPLETE,
  PASSWORD_REQUEST,
  PORTAL_SUSPENDED,
  readyForQuery,
  warning,
  withFormats,
} from './backend-messages.ts'
export {
  type BindMessage,
  type FrontendMessage,
  isPostgresStartup,
  MessageDecoder,
  type ParseMessage,
  type StartupMessage,
  type TargetMessage,
} from './frontend-messages.ts'
export {
  type BackendResponse,
  type EncodedMessages,
  type Field,
  type Notification,
  parseResponse,
  Writer,
} from './protocol.ts'
export { readSettings } from './startup-settings.ts'
export { type Column, decodeRows, encodeParameters, parseRowCount, toColumn } from './values.ts'
