/** `npm run bench -- page`: regenerates `docs/design/performance.md` and `bench/targets.md` without measuring, for example after a target changes. */
import { writePage } from './method/results.ts'

writePage()
