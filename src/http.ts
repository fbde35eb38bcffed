/**
 * `holdfast/http`: paging, files, server-sent events and raw routes on a service's public port (docs/services/http-api.md).
 */
export type { ExternalResponse } from './core/base/errors/error.ts'
export type { CookieOptions, HttpResponse } from './services/model/http-response.ts'
export type { CorsOptions, HttpApiOptions } from './services/model/http-api.ts'
export type { ExternalConventions, FieldStyle } from './calls/model/external-route.ts'
export { errorBody, type ErrorBody, type PublicError } from './services/model/error-body.ts'
export {
  type CursorKey,
  decodeCursor,
  type Page,
  type PageOptions,
  readPage,
} from './services/model/pagination.ts'
export type { HttpRoute } from './calls/model/contract.ts'
export {
  type ByteRange,
  type Channel,
  type Chunks,
  download,
  type Download,
  type DownloadOptions,
  type EventSelection,
  type JobWatch,
  type MappedWorkflowWatch,
  type Push,
  serverSentEvents,
  type StreamedOutput,
  watchJob,
  watchWorkflow,
  type WorkflowWatch,
} from './calls/model/streamed-output.ts'
export { rawRoute, type RawRoute } from './services/model/raw-route.ts'
export type { PgPool } from './core/model/dependency.ts'
export type { UploadContext, UploadedFile, UploadOptions } from './calls/model/upload.ts'
export { withUpload } from './services/model/operation-handler.ts'
