/**
 * A message is a format byte (1) followed by envelopes. Each envelope starts with one of the kind numbers below, which
 * determines its layout; there is no length prefix. Changing a layout requires a new format. Related kinds, such as all
 * requests, must have consecutive numbers, because readers identify them with a range check.
 */
export const MESSAGE_FORMAT = 1

export const VOTE_REQUEST = 1
export const VOTE_RESPONSE = 2
export const APPEND_REQUEST = 3
export const APPEND_RESPONSE = 4
export const HEARTBEAT = 5
export const HEARTBEAT_RESPONSE = 6
export const SNAPSHOT_CHUNK = 7
export const SNAPSHOT_RESPONSE = 8
export const TIMEOUT_NOW = 9

export const REQUEST_COMMAND = 32
export const REQUEST_GET = 33
export const REQUEST_RANGE = 34
export const REQUEST_END_RANGE = 35
export const REQUEST_STATUS = 36
export const REQUEST_CURSOR = 37
export const REQUEST_WATCH = 38
export const REQUEST_GET_MANY = 39
export const REQUEST_ACKNOWLEDGED_COMMAND = 40
export const REQUEST_BACKUP = 41
export const REQUEST_GET_WITH_REQUIREMENTS = 42
export const REQUEST_COMMAND_WITH_REQUIREMENTS = 43
export const REQUEST_MEMBER = 44
export const REQUEST_CHECKSUM_REPORT = 45
export const REQUEST_REPLICA = 46
export const REQUEST_KEYSPACE = 47
/** The end of the range of requests. */
export const REQUEST_LAST = REQUEST_KEYSPACE

export const WATCH = 48
export const CHANGES = 49
/**
 * The envelope kind of a forwarded request. It holds the identity of the original user, then the whole request
 * envelope.
 */
export const FORWARDED_REQUEST = 50
export const COALESCED_HEARTBEAT = 51
export const COALESCED_HEARTBEAT_RESPONSE = 52
/** Further requests, because their range of numbers is full. */
export const REQUEST_PROBE = 53
export const REQUEST_GET_EACH = 54
/** A range request with `search`, for which its flags have no room. */
export const REQUEST_SEARCH = 55

export const RESPONSE_COMMAND = 64
export const RESPONSE_VALUE = 65
export const RESPONSE_ABSENT = 66
export const RESPONSE_ROWS = 67
export const RESPONSE_DONE = 68
export const RESPONSE_JSON = 69
export const RESPONSE_ERROR = 70
export const RESPONSE_CURSOR = 71
export const RESPONSE_EACH = 72
