/**
 * Generates OpenAPI and AsyncAPI documents and typed clients from contracts, and contracts from
 * OpenAPI.
 */
export { generateAsyncApi } from './asyncapi.ts'
export { generateClient } from './client.ts'
export { importOpenApi } from './openapi-import/import-openapi.ts'
export { type CallableOperation, generateOpenApi } from './openapi.ts'
export { generateReferencePage } from './reference-page.ts'
export {
  ANY_TYPE,
  asObject,
  FORM_TYPE,
  JSON_TYPE,
  listOperations,
  normalize,
  resolveRef,
  serverOf,
  type SourceOperation,
  Unsupported,
} from './openapi-import/document.ts'
export { flatten, requiredIn, typesOf } from './openapi-import/merge-schemas.ts'
