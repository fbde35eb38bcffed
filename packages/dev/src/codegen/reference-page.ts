/**
 * Generates an API reference: one HTML page that contains the OpenAPI document and shows it with
 * Swagger UI. The browser loads a fixed version of Swagger UI from a CDN and checks its hash.
 */
import type { System } from 'holdfast/internal'
import { generateOpenApi } from './openapi.ts'

const ASSETS = 'https://cdn.jsdelivr.net/npm/swagger-ui-dist@5.35.0'
const STYLE_HASH = 'sha384-WlYgdmXYOOBWL5apwjDEZwN+U3HmXSSu5R6V5aGxEcf7z+KuRNwBhoxKVN1i3D5I'
const SCRIPT_HASH = 'sha384-gjRm0bEPMeTmMh5jT2cHccIwCUZSTd8YC+j0d0sXw0MdGEfScduGpSyF3ZSSLkX9'

/** Returns the page for the public routes. `servers` are as in `OpenApiOptions`. */
export function generateReferencePage(system: System, servers?: readonly string[]): string {
  // A description could otherwise end the script element.
  const json = JSON.stringify(generateOpenApi(system, { servers })).replaceAll('<', '\\u003c')
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>API reference</title>
<link rel="stylesheet" href="${ASSETS}/swagger-ui.css" integrity="${STYLE_HASH}" crossorigin>
<main>Loading Swagger UI from cdn.jsdelivr.net.</main>
<script src="${ASSETS}/swagger-ui-bundle.js" integrity="${SCRIPT_HASH}" crossorigin></script>
<script>
const spec = ${json}
// Swagger UI warns about any dialect but its default, which extends this one.
delete spec.jsonSchemaDialect
SwaggerUIBundle({ spec, dom_id: 'main', deepLinking: true })
</script>
</html>`
}
