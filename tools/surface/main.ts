/** `npm run surface`: writes the reports of the public surface. */
import { writeFileSync } from 'node:fs'
import { generateReports } from './reports.ts'

for (const { file, text } of await generateReports()) writeFileSync(file, text)
