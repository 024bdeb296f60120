/**
 * The name of the log in the store that holds a topic's outbox: its events until they are relayed to Kafka. The `+`
 * makes it an invalid topic name, so it cannot collide with one.
 */
export const outboxTopic = (topic: string): string => `+${topic}`
