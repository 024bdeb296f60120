import type { Dure } from '../../../app/dure.ts'
import type { internal } from '../../../foundation/internal.ts'

/** What `adminApp` uses of the result of `openStores`. Unlike `Stores`, this type compiles without the types of `pg`. */
export interface AdminStores {
  readonly all: readonly { readonly dure: Dure }[]
  storeOf(key: string): { readonly number: number }
  status(): Promise<{
    readonly servers: readonly { readonly name: string; readonly error?: string }[]
    readonly stores: readonly {
      readonly state: 'open' | 'moving' | 'unavailable'
      readonly server?: string
      readonly problem?: string
    }[]
  }>
  metrics(): Promise<string>
  /** @internal */
  readonly [internal]: {
    readonly servers: readonly string[]
    /** Where this process last found each store. */
    readonly lastServers: readonly (string | undefined)[]
  }
}

export const isStores = (value: Dure | AdminStores): value is AdminStores =>
  typeof (value as Partial<AdminStores> | undefined)?.storeOf === 'function'
