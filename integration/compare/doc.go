// Package compare compares Warren with RabbitMQ: with its recorded answers in `make test`, and with live clusters and foreign
// clients in `make compare`.
package compare
