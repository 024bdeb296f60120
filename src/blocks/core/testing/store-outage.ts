import { DureError } from '../../../foundation/errors.ts'
import type { ReferenceLease } from '../../../ports/key-value/reference/reference-lease.ts'
import type { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'

/**
 * Makes a client's store fail while `isDown` is true. Its leases are not renewed from the start of an outage, so an outage
 * must outlast them. Call it before the client has opened a session.
 */
export function withOutages(store: ReferenceStore): { isDown: boolean } {
  const leases: ReferenceLease[] = []
  const grant = store.lease.bind(store)
  const { checkOpen } = store as unknown as { checkOpen(options: unknown): void }
  let isDown = false
  Object.assign(store, {
    async lease(...options: Parameters<typeof grant>) {
      leases.push(await grant(...options))
      return leases.at(-1)
    },
    checkOpen(options: unknown) {
      checkOpen.call(store, options)
      if (isDown) throw new DureError('unavailable', 'the store is down', { retryable: true })
    },
  })
  return {
    get isDown() {
      return isDown
    },
    set isDown(value) {
      isDown = value
      if (value) for (const lease of leases.splice(0)) lease.abandon()
    },
  }
}
