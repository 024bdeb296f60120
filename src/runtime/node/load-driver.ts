import { createRequire } from 'node:module'
import { DureError } from '../../foundation/errors.ts'
import { packagesFrom } from './native-package.ts'

/** Loads a driver that not everybody needs, at once: for calls that open something and do nothing yet. */
export function loadDriverPackage(name: string, purpose: string): object {
  try {
    return createRequire(packagesFrom)(name)
  } catch (cause) {
    throw new DureError('unsupported', `${purpose} need the package ${name}: npm install ${name}`, { cause })
  }
}
