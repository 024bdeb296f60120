import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import { expect, test } from 'vitest'
import { testDure } from '../../../src/entries/testing.ts'
import { expectContent, first } from '../../support/block-suites/blob-suite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

/** Each provides `first` as a stream that shows how many bytes it has. */
const countedStreams: Record<string, (cleanup: AsyncDisposableStack) => Promise<Readable>> = {
  async file() {
    const directory = temporaryDirectory('blob')
    await writeFile(join(directory, 'file'), first)
    return createReadStream(join(directory, 'file'))
  },
  async request(cleanup) {
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const sent = fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
      method: 'PUT',
      body: first,
    })
    const [request, response] = await once(server, 'request')
    cleanup.defer(async () => {
      response.end()
      await sent
      server.close().closeAllConnections()
    })
    return request
  },
}

test.for(Object.keys(countedStreams).flatMap((kind) => [4, 3].map((restored) => ({ kind, restored }))))(
  'a $kind whose first 4 bytes were read is stored only if all were put back ($restored)',
  async ({ kind, restored }) => {
    await using dure = await testDure()
    await using cleanup = new AsyncDisposableStack()
    const blobs = dure.blobs('files')
    const source = await countedStreams[kind]!(cleanup)
    await once(source, 'readable')
    source.unshift(source.read(4).subarray(0, restored))
    const put = blobs.put('a', source)
    if (restored === 4) {
      await put
      await expectContent(blobs, 'a', first)
    } else {
      await expect(put).rejects.toThrow('already been read')
      expect(await blobs.get('a')).toBeUndefined()
    }
  },
)
