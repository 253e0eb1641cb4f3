"""proton_broker.py ADDRESS FILE: a server of Qpid Proton with one queue, which it keeps in that file. It admits anybody."""
import sqlite3
import sys

from proton import Message
from proton.handlers import MessagingHandler
from proton.reactor import Container


class Broker(MessagingHandler):
    def __init__(self, address, file):
        super().__init__()
        self.address, self.sender, self.last = address, None, 0
        self.store = sqlite3.connect(file, isolation_level=None)
        self.store.executescript("pragma journal_mode = wal; pragma synchronous = off;"
                                 "create table if not exists queue (id integer primary key autoincrement, message)")

    def on_start(self, event):
        event.container.listen(self.address)

    def on_link_opening(self, event):
        link = event.link
        link.source.address, link.target.address = link.remote_source.address, link.remote_target.address
        if link.is_sender:  # it takes the place of the last one, and gets all that was not accepted
            self.sender, self.last = link, 0

    def on_message(self, event):
        self.store.execute("insert into queue (message) values (?)", [event.message.encode()])
        self.on_sendable(event)

    def on_sendable(self, event):
        credit = self.sender.credit if self.sender else 0
        for self.last, encoded in self.store.execute("select * from queue where id > ? limit ?", [self.last, credit]).fetchall():
            message = Message()
            message.decode(encoded)
            self.sender.send(message, tag=str(self.last))

    def on_accepted(self, event):
        self.store.execute("delete from queue where id = ?", [int(event.delivery.tag)])


Container(Broker(*sys.argv[1:])).run()
