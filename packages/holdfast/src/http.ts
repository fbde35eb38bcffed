/**
 * `holdfast/http`: paging, files, server-sent events and raw routes on a service's public port (docs/build/http-api.md).
 */
export type { ExternalResponse } from './base/errors/error.ts'
export type { CookieOptions, HttpResponse } from './model/http-response.ts'
export type { CorsOptions, HttpApiOptions } from './model/http-api.ts'
export type { ExternalConventions, FieldStyle } from './model/external-route.ts'
export { errorBody, type ErrorBody, type PublicError } from './model/error-body.ts'
export {
  type CursorKey,
  decodeCursor,
  type Page,
  type PageOptions,
  readPage,
} from './model/pagination.ts'
export type { HttpRoute } from './model/contract.ts'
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
} from './model/streaming/streamed-output.ts'
export { rawRoute, type RawRoute } from './model/streaming/raw-route.ts'
export type { PgPool } from './model/dependency.ts'
export type { UploadContext, UploadedFile, UploadOptions } from './model/streaming/upload.ts'
export { withUpload } from './model/handler.ts'
