import type { LeaseId } from '../../../foundation/ids.ts'
import type { ClusterOperation } from '../../../ports/access/role.ts'
import type { AppendOperation } from '../../wire/command/command.ts'

/** A permission that a request requires. */
export type RequiredPermission =
  | { readonly kind: 'read'; readonly key: Uint8Array }
  | {
      readonly kind: 'write'
      readonly key: Uint8Array
      /** If set, the request needs write permission for the whole range from `key` to this key. */
      readonly to?: Uint8Array | undefined
      /** Set for an append, which a publisher may be allowed without write access. */
      readonly append?: AppendOperation
    }
  | { readonly kind: 'list' | 'watch'; readonly from: Uint8Array; readonly to: Uint8Array }
  /** Permission to renew or end a lease, which affects every key attached to it. */
  | { readonly kind: 'lease'; readonly lease: LeaseId }
  | { readonly kind: 'operate'; readonly operation: ClusterOperation; readonly what?: string }
  | { readonly kind: 'administer'; readonly what: string }
