/**
 * The `holdfast` command and its operational subcommands. `holdfast-dev` adds the others, using these helpers.
 */
export { FOLDER, WITH_JSON } from './arguments.ts'
export { factRecord, thrownText } from './format-error.ts'
export { countText, durationText, listText, plural, shareText } from './format.ts'
export { failureOf, paint, print, printJson, reportFailure, save } from './output.ts'
export { findFile, importUserModule, loadSystem, systemFile } from './project/load-system.ts'
