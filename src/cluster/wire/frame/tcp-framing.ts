import type { Framing } from '../../../runtime/node/network/framing.ts'
import { PROTOCOL_VERSION_MAX, PROTOCOL_VERSION_MIN } from '../protocol-version.ts'
import { HEADER_BYTES, PAYLOAD_BYTES_MAX, writeHeader } from './frame.ts'
import { StreamFrameDecoder } from './frame-decoder.ts'
import { decodeGreeting, encodeGreeting, GREETING_BYTES_MAX } from './greeting.ts'

/**
 * The framing of Dure's messages over TCP. Pass it to the network of the Node runtime.
 *
 * ```ts
 * await createNodeRuntime({ directory, network: { framing: tcpFraming, clusterId: 'demo', nodeId: 1 } })
 * ```
 */
export const tcpFraming: Framing = {
  headerBytes: HEADER_BYTES,
  payloadBytesMax: PAYLOAD_BYTES_MAX,
  versionMin: PROTOCOL_VERSION_MIN,
  versionMax: PROTOCOL_VERSION_MAX,
  versionAdvice: (peerVersionMax) =>
    peerVersionMax > PROTOCOL_VERSION_MAX
      ? 'update the older one'
      : 'Dure 0.4.0 and older do not work with 0.9.0 and later: upgrade such a client; upgrade such a cluster to 0.8.0 first, or stop all its nodes and start them with the new release',
  writeHeader,
  decoder: () => new StreamFrameDecoder(GREETING_BYTES_MAX, PAYLOAD_BYTES_MAX),
  encodeGreeting,
  decodeGreeting,
}
