/** The name of the stored sequence that holds a topic's events until they are relayed. It is not a valid topic name. */
export const outboxTopic = (topic: string): string => `+${topic}`
