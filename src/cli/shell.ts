import type { Readable, Writable } from 'node:stream'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import type { TlsSource } from '../runtime/node/network/tls.ts'
import type { Style } from '../terminal/style.ts'

type Terminal = Writable & { readonly isTTY?: boolean; readonly columns?: number }

/**
 * A command's access to the outside: streams, environment, signals and cluster connections. Tests provide their own.
 */
export interface Shell {
  readonly stdin: Readable & { readonly isTTY?: boolean }
  /** Standard output, which receives only data. */
  readonly stdout: Terminal
  /** Standard error, which receives messages and progress. */
  readonly stderr: Terminal
  readonly env: NodeJS.ProcessEnv
  /** Aborts at the first Ctrl-C, SIGTERM or SIGHUP. */
  readonly interrupted: AbortSignal
  /** Aborts at the second signal, which means exit immediately. */
  readonly killed: AbortSignal
  connect(options: ConnectOptions): Promise<KeyValueStore>
}

export interface ConnectOptions {
  readonly addresses: readonly string[]
  /** If true, requests go only to the first address. */
  readonly pinned: boolean
  /** The TLS settings, if the cluster's nodes use certificates. */
  readonly tls?: TlsSource
  /** The user's token (default: `DURE_USER_TOKEN`). */
  readonly token?: string
  /** Works on a cluster of any format. By default calls fail until the cluster is migrated. */
  readonly anyFormat?: boolean
}

/** The color style of each stream. */
export interface Styles {
  readonly stdout: Style
  readonly stderr: Style
}
