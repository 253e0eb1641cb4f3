package simulation

// queueDefinition is the queue q in a file of definitions.
const queueDefinition = `"queues":[{"name":"q","vhost":"/","durable":true,"auto_delete":false,"arguments":{}}]`
