import { DureError } from './errors.ts'

/** The error for an optional package whose import failed. `ifMissing` is the message for a package that is not installed. */
export function driverError(name: string, cause: unknown, ifMissing: string): DureError {
  const [reason = ''] = String((cause as Partial<Error> | undefined)?.message ?? cause).split('\n')
  // Extract the name of the missing module from the error, because `ifMissing` applies only if the package itself is
  // missing, and not one of its dependencies.
  const missing = /(?:cannot find|could not find|could not resolve)[\w :]*['"]([^'"]+)['"]/i.exec(reason)?.[1]
  const message =
    missing === name || missing?.startsWith(`${name}/`)
      ? ifMissing
      : `the package ${name} failed to load: ${reason}; if this program is a bundle, leave the package out (--external:${name}) and install it beside the bundle; otherwise reinstall it, and check that it supports this version of Node`
  return new DureError('unsupported', message, { cause })
}
