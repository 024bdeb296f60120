import type { Version } from './version.ts'

/** Holds if the key has this version. The version `absent` means that the key must not exist. */
export interface Comparison {
  readonly key: Uint8Array
  readonly version: Version
}
