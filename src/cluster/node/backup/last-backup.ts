import { utf8 } from '../../../foundation/bytes.ts'

/**
 * The row that holds the time of the last verified backup, in milliseconds since 1970, as decimal text. Every release
 * treats this key space as the nodes' own, so writing the row does not disturb a running `dure copy`.
 */
export const lastBackupKey: Uint8Array = utf8('+copies\0backup')
