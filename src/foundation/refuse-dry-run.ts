import { DureError } from './errors.ts'

/** For destructive calls that have no dry run. Other unknown options may be ignored, but ignoring this one loses data. */
export function refuseDryRun(call: string, options: object | undefined): void {
  if ((options as { readonly dryRun?: unknown } | undefined)?.dryRun)
    throw new DureError('invalid', `${call} has no dry run, so nothing was done: remove the option "dryRun"`)
}
