/** The system that `holdfast doctor` loads. */
import type { System } from 'holdfast'
import { createVault } from './vault.ts'

export const vaults: System = createVault('quorum')
