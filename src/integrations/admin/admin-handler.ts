import type { Dure } from '../../app/dure.ts'
import { type AdminOptions, checkAdminOptions } from '../../dashboard/api/admin/admin-options.ts'
import type { AdminHandler } from '../../dashboard/api/admin/admin-request.ts'
import { componentsOf } from '../components-of.ts'

/** Checks the arguments at once, and loads the server on the first request, so that importing an integration stays fast. */
export function adminHandler<Native>(dure: Dure, options: AdminOptions<Native>): AdminHandler<Native> {
  componentsOf(dure, 'adminApp')
  checkAdminOptions(options)
  let loaded: Promise<AdminHandler<Native>> | undefined
  return async (request) => {
    loaded ??= import('../../dashboard/api/admin/admin-server.ts').then(({ adminServer }) =>
      adminServer(dure, options),
    )
    return (await loaded)(request)
  }
}

/** Removes from a request target as many segments as the pattern of the mount point has, such as `/:tenant/admin`. */
export function targetBelow(mountPattern: string, target: string): string {
  const segments = mountPattern.split('/').filter((segment) => segment !== '').length
  return target.replace(new RegExp(`^(?:/+[^/?]+){${segments}}`), '')
}
