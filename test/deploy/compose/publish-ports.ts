/** Forwards TCP as Docker does for published ports: `node publish-ports.ts FROM_HOST:PORT=TO_HOST:PORT …`. */
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'

for (const mapping of process.argv.slice(2)) {
  const [fromHost, fromPort, toHost, toPort] = mapping.split(/[:=]/)
  createServer({ noDelay: true }, (client) => {
    const server = connect({ host: toHost, port: Number(toPort), noDelay: true })
    // A failure closes the client's connection, which is how the client learns of it.
    pipeline(client, server, client, () => {})
  }).listen(Number(fromPort), fromHost)
}
