import type { LeaseId } from '../../../foundation/ids.ts'
import type { ClusterOperation } from '../../../ports/access/role.ts'
import type { AppendOperation } from '../../wire/command/command.ts'

/** What somebody must be allowed to do for a request to be served. */
export type RequiredPermission =
  | { readonly kind: 'read'; readonly key: Uint8Array }
  | {
      readonly kind: 'write'
      readonly key: Uint8Array
      /** Set if every key up to this one may be written. */
      readonly to?: Uint8Array | undefined
      /** Set for an append, which a publisher may be allowed without write access. */
      readonly append?: AppendOperation
    }
  | { readonly kind: 'list' | 'watch'; readonly from: Uint8Array; readonly to: Uint8Array }
  /** To keep or end a lease: all that hangs on it goes or stays with it. */
  | { readonly kind: 'lease'; readonly lease: LeaseId }
  | { readonly kind: 'operate'; readonly operation: ClusterOperation; readonly what?: string }
  | { readonly kind: 'administer'; readonly what: string }
