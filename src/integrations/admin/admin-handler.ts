import type { Dure } from '../../app/dure.ts'
import { type AdminOptions, checkAdminOptions } from '../../dashboard/api/admin/admin-options.ts'
import type { AdminHandler } from '../../dashboard/api/admin/admin-request.ts'
import { type AdminStores, isStores } from '../../dashboard/api/admin/admin-stores.ts'
import { componentsOf } from '../components-of.ts'

/**
 * Creates the request handler of the admin console. It validates its arguments immediately, but loads the console's
 * code only on the first request, so that importing a framework integration stays fast.
 */
export function adminHandler<Native>(
  served: Dure | AdminStores,
  options: AdminOptions<Native>,
): AdminHandler<Native> {
  if (!isStores(served)) componentsOf(served, 'adminApp')
  checkAdminOptions(options)
  let loaded: Promise<AdminHandler<Native>> | undefined
  return async (request) => {
    loaded ??= load(served, options)
    return (await loaded)(request)
  }
}

async function load<Native>(
  served: Dure | AdminStores,
  options: AdminOptions<Native>,
): Promise<AdminHandler<Native>> {
  if (isStores(served))
    return (await import('../../dashboard/api/admin/stores/stores-server.ts')).storesServer(served, options)
  return (await import('../../dashboard/api/admin/admin-server.ts')).adminServer(served, options)
}

/**
 * Strips the mount path from a request's URL, by removing as many leading segments as the mount pattern has. The
 * pattern may contain parameters, as in `/:tenant/admin`.
 */
export function targetBelow(mountPattern: string, target: string): string {
  // A slash in a parameter's character class, as in `:tenant{[^/]+}`, does not separate segments.
  const withoutClasses = mountPattern.replaceAll(/\[.*?\]/g, '')
  const segments = withoutClasses.split('/').filter((segment) => segment !== '').length
  return target.replace(new RegExp(`^(?:/+[^/?]+){${segments}}`), '')
}
