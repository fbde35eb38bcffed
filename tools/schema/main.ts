/**
 * Writes `schema.sql` and the diagram of a job's states (`npm run docs -- schema`).
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { DESIGN_PAGE, withJobStates } from './job-states-diagram.ts'
import { generateSchemaFile, SCHEMA_FILE } from './schema-file.ts'

writeFileSync(SCHEMA_FILE, await generateSchemaFile())
writeFileSync(DESIGN_PAGE, withJobStates(readFileSync(DESIGN_PAGE, 'utf8')))
