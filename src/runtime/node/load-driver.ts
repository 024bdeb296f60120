import { createRequire } from 'node:module'
import { driverError } from '../../foundation/driver-error.ts'
import { packagesFrom } from './native-package.ts'

/** Loads an optional database driver package with `require`, so that synchronous functions can use it. */
export function loadDriverPackage(name: string, purpose: string): object {
  try {
    return createRequire(packagesFrom)(name)
  } catch (cause) {
    throw driverError(name, cause, `${purpose} need the package ${name}: npm install ${name}`)
  }
}
