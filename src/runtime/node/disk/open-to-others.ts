import { realpathSync, statSync } from 'node:fs'
import { dirname } from 'node:path'
import { isWindows } from '../platform/system.ts'

const OTHERS_MAY_ENTER = 0o001

/** Whether every user of the machine can enter this existing directory. False on Windows, which has no such modes. */
export function isOpenToOthers(directory: string): boolean {
  if (isWindows) return false
  for (let path = realpathSync(directory); ; path = dirname(path)) {
    if ((statSync(path).mode & OTHERS_MAY_ENTER) === 0) return false
    if (path === dirname(path)) return true
  }
}
