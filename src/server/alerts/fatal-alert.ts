import { spawnSync } from 'node:child_process'
import type { Trouble } from '../../foundation/trouble.ts'
import { requestOf } from '../../runtime/node/webhook.ts'

const TIMEOUT_MS = 5_000
const POST = `fetch(...JSON.parse(require('fs').readFileSync(0, 'utf8'))).then(() => process.exit())`

/**
 * Tells a webhook why this node stops, with one try. Another process sends it while this one blocks: a node with wrong rows or a broken disk must not
 * answer one more request.
 */
export function sendFatalAlert(url: URL, trouble: Trouble): void {
  const input = JSON.stringify(requestOf(url, [{ ...trouble, count: 1 }]))
  spawnSync(process.execPath, ['-e', POST], { input, timeout: TIMEOUT_MS, killSignal: 'SIGKILL' })
}
