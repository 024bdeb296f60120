import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { openLmdbTables } from '../../cluster/storage/table/lmdb/lmdb-table-store.ts'
import { tcpFraming } from '../../cluster/wire/frame/tcp-framing.ts'
import { DureNode } from '../../proof/maelstrom/node/dure-node.ts'
import { createNodeRuntime } from '../../runtime/node/node-runtime.ts'
import { removeSync } from '../../runtime/node/platform/files.ts'
import { makePrivateDirectorySync } from '../../runtime/node/platform/private-files.ts'

export interface DureNodeStreams {
  readonly stdin: Readable
  readonly stdout: Writable
  /** The data directory. By default, a temporary one that is removed on exit. */
  readonly directory: string | undefined
}

/** Maximum bytes queued for output. Beyond it, messages to peers are dropped, as on a congested network. */
const QUEUE_BYTES_MAX = 32 << 20

/** Runs a Dure node that speaks the Maelstrom protocol on stdin and stdout, until stdin is closed. */
export async function runDureNode({ stdin, stdout, directory }: DureNodeStreams): Promise<void> {
  const own = directory ?? mkdtempSync(join(tmpdir(), 'dure-maelstrom-'))
  makePrivateDirectorySync(own)
  const runtime = await createNodeRuntime({
    directory: own,
    network: { framing: tcpFraming, clusterId: 'maelstrom', nodeId: 0 },
  })
  try {
    await new Promise<void>((resolve, reject) => {
      const node = new DureNode({
        runtime,
        openTables: (done) =>
          openLmdbTables({ directory: join(own, 'tables'), abort: (reason) => runtime.abort(reason) }, done),
        write(line) {
          if (stdout.writableLength > QUEUE_BYTES_MAX) return false
          stdout.write(`${line}\n`)
          return true
        },
        onFailure: reject,
      })
      const lines = createInterface({ input: stdin })
      lines.on('line', (line) => node.receive(line))
      lines.on('close', () => node.close(resolve))
    })
  } finally {
    await runtime.close()
    if (directory === undefined) removeSync(own)
  }
}
